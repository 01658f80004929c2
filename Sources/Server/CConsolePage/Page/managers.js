// An object's managedFields. Each entry has a manager's name, and the time of its last change, which is 0 if unknown.

const newestTime = entries => entries.reduce((newest, entry) => Math.max(newest, entry.time), 0);

/**
 * The entry of the client that wrote a version; undefined if the entries do not tell. A write that bypasses the API
 * server keeps the entries or brings back older ones, so only a new entry counts. `kubectl scale` records no time.
 */
export function writer(entries, earlier) {
    const newest = newestTime(entries);
    if (newest < newestTime(earlier)) return undefined;

    const identity = entry => `${entry.time} ${entry.name}`;
    const known = new Set(earlier.map(identity));
    const candidates = entries.filter(entry => !known.has(identity(entry)) && [newest, 0].includes(entry.time));
    if (new Set(candidates.map(identity)).size === 1) return candidates[0];
}

/** The lines of an object, in protobuf or JSON, without its metadata.managedFields. */
export function withoutManagedFields(lines) {
    const metadata = lines.findIndex(line => line === "metadata:" || line === '  "metadata": {');
    if (metadata < 0) return lines;

    const indentation = line => line.match(/^ */)[0].length;
    function endOfBlock(start) {
        let end = start + 1;
        while (end < lines.length && indentation(lines[end]) > indentation(lines[start])) end++;
        // JSON closes a block on a line of its own.
        if (/[[{]$/.test(lines[start])) end++;
        return end;
    }

    let heading = '    "managedFields": [';
    if (lines[metadata] === "metadata:") heading = "  managedFields:";
    const start = lines.indexOf(heading, metadata);
    if (start < 0 || start >= endOfBlock(metadata)) return lines;
    return lines.slice(0, start).concat(lines.slice(endOfBlock(start)));
}
