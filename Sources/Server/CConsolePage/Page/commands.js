// The commands that undo a change. Each function returns nothing if no command line can name the key.

// The resources whose path in the store is not their name. KubernetesKinds.swift has the same list.
const RESOURCES = new Map([
    ["minions", "nodes"], ["ingress", "ingresses"], ["controllers", "replicationcontrollers"],
    ["services/specs", "services"], ["services/endpoints", "endpoints"],
]);
// The path of a resource, which may begin with its group, an optional namespace, and a name.
const OBJECT_KEY = /^\/registry\/(services\/\w+|\w[\w-]*\.[\w.-]+\/\w[\w-]*|\w+)\/(?:(\w[^/]*)\/)?([^/]+)$/;

/** Quotes a word by the rule of Quoting.swift. */
function shellWord(text) {
    if (/^(?!=)[\w/.:,@+=-]+$/.test(text)) return text;
    return `'${text.replace(/['\\]/g, "'\\$&'")}'`;
}

/** Decodes a key's %XX, unless it has characters that would not survive on a page and in a terminal. */
function typable(key) {
    try {
        const text = decodeURIComponent(key);
        if (!/\p{C}|[^\P{Z} ]/u.test(text)) return text;
    } catch {
        // The key is not UTF-8.
    }
}

export function undeleteCommand(key, revision) {
    const text = typable(key);
    return text && `martletctl undelete --exact ${shellWord(text)} --to-revision ${revision}`;
}

export function revertCommand(key, revision) {
    const parts = typable(key)?.match(OBJECT_KEY);
    if (!parts) return undefined;

    const [, path, namespace, name] = parts;
    const resource = RESOURCES.get(path) ?? path.split("/").reverse().join(".");

    // As a word of its own, a name such as --yes would be a flag.
    const words = ["martletctl", "revert", `${resource}/${name}`];
    if (namespace) words.push("-n", namespace);
    return `${words.map(shellWord).join(" ")} --to-revision ${revision}`;
}
