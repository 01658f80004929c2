// The difference of two lists of lines, by their longest common subsequence.

// The size limit of the comparison table. A larger change is shown as one replaced block.
const CELLS_MAX = 4_000_000;
const CONTEXT = 4;

export function diff(before, after) {
    const shorter = Math.min(before.length, after.length);
    let [head, tail] = [0, 0];
    while (head < shorter && before[head] === after[head]) head++;
    while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
    const middle = lines => lines.slice(head, lines.length - tail);
    return marked("same", after.slice(0, head))
        .concat(changes(middle(before), middle(after)), marked("same", after.slice(after.length - tail)));
}

const marked = (kind, lines) => lines.map(text => ({kind, text}));

function changes(before, after) {
    const lines = [];
    let [b, a] = [0, 0];
    if (before.length * after.length <= CELLS_MAX) {
        // Each cell holds the number of common lines in `before` from `row` on and `after` from `column` on.
        const width = after.length + 1;
        const common = new Uint16Array((before.length + 1) * width);
        for (let row = before.length - 1; row >= 0; row--) {
            for (let column = after.length - 1; column >= 0; column--) {
                const cell = row * width + column;
                common[cell] = before[row] === after[column]
                    ? common[cell + width + 1] + 1 : Math.max(common[cell + width], common[cell + 1]);
            }
        }
        while (b < before.length && a < after.length) {
            const cell = b * width + a;
            const kind = before[b] === after[a] ? "same"
                : common[cell + width] >= common[cell + 1] ? "removed" : "added";
            lines.push({kind, text: kind === "added" ? after[a] : before[b]});
            if (kind !== "added") b++;
            if (kind !== "removed") a++;
        }
    }
    return lines.concat(marked("removed", before.slice(b)), marked("added", after.slice(a)));
}

/** Replaces the lines that are far from a change by a remark. */
export function withContext(lines) {
    const result = [];
    let skipped = 0;
    lines.forEach((line, index) => {
        const near = lines.slice(Math.max(0, index - CONTEXT), index + CONTEXT + 1);
        skipped = near.some(other => other.kind !== "same") ? 0 : skipped + 1;
        if (skipped > 1) result.pop();
        result.push(skipped > 1 ? {kind: "remark", text: `${skipped} unchanged lines`} : line);
    });
    return result;
}
