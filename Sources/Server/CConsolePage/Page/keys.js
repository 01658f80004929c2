// The page "Keys": a browser of prefixes, and the versions of one key.
import {read, request} from "./api.js";
import {revertCommand, undeleteCommand} from "./commands.js";
import {diff, withContext} from "./diff.js";
import {address, badge, box, button, card, command, element, empty, small, span, table} from "./dom.js";
import {bytes, count, keyName, localTime} from "./format.js";
import {withoutManagedFields, writer} from "./managers.js";
import {describe} from "./values.js";

const LINES_MAX = 5000;
const isCompacted = error => error.status === 410;
const folder = key => key.slice(0, key.lastIndexOf("/") + 1);
export const keyAddress = key => address("keys", {prefix: folder(key), key});

export function crumbs(page, prefix) {
    const link = (text, prefix) => element("a", {class: "key", href: address(page, {prefix})}, text);
    return span("crumbs", link("all ", ""), [...prefix.matchAll(/\/*[^/]+\/?/g)].map(
        part => link(keyName(part[0]), prefix.slice(0, part.index + part[0].length))));
}

export function keysPage(main, parameters, signal) {
    const [prefix, from, key] = ["prefix", "from", "key"].map(name => parameters.get(name) ?? "");
    const input = element("input", {id: "prefix", "aria-label": "Prefix", placeholder: "Go to a prefix (press /)"});
    const onsubmit = event => {
        event.preventDefault();
        location.hash = address("keys", {prefix: input.value.replace(/[^ -~]+/gu, encodeURIComponent)});
    };
    const listing = box("card listing");
    const detail = box("stack", key ? keyView(key, signal) : box("card", empty("Choose a key to see its versions.")));
    main.append(box("bar", crumbs("keys", prefix), element("form", {onsubmit}, input)),
        box("browser", listing, detail));

    function link(row) {
        const name = keyName(row.key.slice(folder(prefix).length) || row.key);
        if (row.isPrefix) return element("a", {class: "key", href: address("keys", {prefix: row.key})}, name);
        // The listing stays as it is, with its focus and its scroll position.
        const onclick = event => {
            if (event.ctrlKey || event.metaKey) return;
            event.preventDefault();
            history.replaceState(null, "", event.target.href);
            listing.querySelector("[aria-current]")?.removeAttribute("aria-current");
            event.target.ariaCurrent = "true";
            detail.replaceChildren(keyView(row.key, signal));
        };
        const href = address("keys", {prefix, from, key: row.key});
        return element("a", {class: "key", href, "aria-current": row.key === key && "true", onclick}, name);
    }
    read("keys", {prefix, from}, signal).then(({rows, next}) => {
        const cells = rows.map(row => [link(row), row.isPrefix ? count(row.keys) : "", bytes(row.bytes)]);
        listing.append(rows.length ? table(["Name", "Keys", "Size"], cells) : empty("No readable keys"));
        if (next) listing.append(empty(element("a", {href: address("keys", {prefix, from: next})}, "Next page")));
    }, error => listing.append(empty(error.message)));
}

function keyView(key, signal) {
    const [choices, shown] = [box("versions"), box("version")];
    let chosen;

    async function choose(version, choice) {
        chosen = version;
        for (const other of choices.children) other.ariaPressed = other === choice;
        const view = await versionView(key, version, signal).catch(failureView);
        if (chosen === version) shown.replaceChildren(...view);
    }
    function failureView(error) {
        if (!isCompacted(error)) return [empty(error.message)];
        return [empty(["The store was compacted since this list was read. ", button("Read it again", () => {
            chosen = undefined;
            choices.replaceChildren();
            load(0);
        })])];
    }
    function add({versions, next}) {
        for (const version of versions) {
            const text = count(version.revision) + (version.version ? "" : " deleted");
            const choice = choices.appendChild(button(text, () => choose(version, choice)));
            if (!chosen) choose(version, choice);
        }
        if (!chosen) shown.replaceChildren(empty("The key does not exist."));
        choices.append(!next ? small("No older version is kept.") : button("Look for older ones", event => {
            event.target.remove();
            load(next);
        }));
    }
    const load = revision =>
        read("versions", {key, revision}, signal).then(add, error => shown.replaceChildren(empty(error.message)));
    if (key.includes("/secrets/")) shown.append(empty(button("Show this secret", event => {
        event.target.remove();
        load(0);
    })));
    else load(0);
    return card(span("key", keyName(key)), "Revisions since the last compaction", choices, shown);
}

async function readValue(key, revision, signal) {
    const response = await request("value", {key, revision}, signal);
    const content = new Uint8Array(await response.arrayBuffer());
    const size = Number(response.headers.get("x-value-bytes"));
    const cut = size > content.length ? `, cut at ${bytes(content.length)}` : "";
    return {...describe(content), size: bytes(size) + cut};
}

async function versionView(key, {revision, version, lastRevision}, signal) {
    // Most objects were written before the last compaction, so their own revision cannot be read any more.
    const value = version ? await readValue(key, lastRevision, signal) : {format: "deleted", lines: []};
    const before = version === 1 ? null : await readValue(key, revision - 1, signal).catch(error => {
        if (!isCompacted(error)) throw error;
    });
    const text = box("lines");
    const mode = (title, makeLines) => button(title, event => {
        for (const other of modes) other.ariaPressed = other === event.target;
        const lines = makeLines();
        const tags = {same: "div", added: "ins", removed: "del", remark: "small"};
        text.replaceChildren(...lines.slice(0, LINES_MAX).map(line => element(tags[line.kind], {}, line.text)));
        if (lines.length > LINES_MAX) text.append(small(`${count(lines.length - LINES_MAX)} more lines are not shown`));
    });
    const modes = [
        before && mode("Changes", () => changedLines(before, value)),
        version && mode("Value", () => value.lines.map(text => ({kind: "same", text}))),
    ].filter(Boolean);
    modes[0]?.click();
    const title = element("h3", {}, value.title, " ", badge("muted", value.format), " ",
        version > 0 && small(`version ${count(version)} · ${value.size}`));

    const remarks = [];
    if (version === 0) remarks.push(undoView("bring it back", undeleteCommand(key, revision)));
    else remarks.push(writerView(value, before));
    if (before && value.isObject) {
        remarks.push(undoView("undo this change and all later ones", revertCommand(key, revision - 1)));
    }
    return [box("bar", title, modes), ...remarks.filter(Boolean), text];
}

function changedLines(before, after) {
    return withContext(diff(withoutManagedFields(before.lines), withoutManagedFields(after.lines)));
}

function writerView(value, before) {
    const entry = writer(value.managers, before?.managers ?? []);
    if (!entry) return undefined;

    // Without the version before, the entry may be older than this write.
    let text = `Last recorded write by ${entry.name}`;
    if (before) text = `Written by ${entry.name}`;
    if (entry.time) text += ` at ${localTime(entry.time)}`;
    return box("writer", text);
}

function undoView(purpose, line) {
    const text = `This prints a plan to ${purpose}. After the next compaction, add --from BACKUPS.`;
    return line && box("undo", small(text), command(line));
}
