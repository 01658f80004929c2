// The page "Store": the contents by prefix, the largest objects, and the clients that write most.
import {read, repeat} from "./api.js";
import {ownReport, quotaTile} from "./cluster.js";
import {address, box, card, element, empty, span, table, tile, update} from "./dom.js";
import {bytes, count, keyName, rate} from "./format.js";
import {crumbs, keyAddress} from "./keys.js";

const COLUMNS = [["total", "Share"], ["bytes", "Current"], ["historyBytes", "History"], ["keys", "Keys"],
    ["revisions", "Revisions"], ["recentWrites", "Writes/s"], ["watchers", "Watchers"]];

export function storePage(main, parameters, signal) {
    const prefix = parameters.get("prefix") ?? "";
    const [totals, rows, largest, writers] = ["tiles", "stack", "stack", "stack"].map(name => box(name));
    rows.append(box("card", empty("Counting keys…")));
    main.append(totals, rows, box("halves", largest, writers));
    let order = "total";

    function show(usage) {
        const sortBy = column => event => {
            event.preventDefault();
            order = column;
            show(usage);
            rows.querySelector("th [aria-current]").focus();
        };
        const headings = COLUMNS.map(([column, title]) => element("a",
            {href: "#store", "aria-current": column === order && "true", onclick: sortBy(column)}, title));
        const history = usage.isHistoryComplete ? "since the last compaction"
            : `of the last ${count(usage.revision - usage.historyAfter)} revisions only`;
        update(rows, card(prefix ? crumbs("store", prefix) : "Contents by resource",
            `History ${history} · writes of the last minute · watchers of this member`,
            usage.rows.length ? table(["Prefix", ...headings], usageRows(usage, order, prefix)) : empty("No keys")));
        update(largest, card("Largest objects", "", table(["Key", "Size"], usage.largest.map(row =>
            [element("a", {class: "key", href: keyAddress(row.key)}, keyName(row.key)), bytes(row.bytes)]))));
    }
    const refresh = () =>
        read("usage", {prefix}, signal).then(show, error => update(rows, box("card", empty(error.message))));
    // An open page keeps the member scanning for a twentieth of the time at most.
    repeat(refresh, took => Math.max(5000, took * 20), signal);

    return cluster => {
        const store = ownReport(cluster)?.store;
        if (!store) return;
        update(totals, quotaTile(cluster),
            tile("Keys", count(store.keys), `revision ${count(store.revision)}`),
            tile("History", bytes(store.historyBytes), `${count(store.oldVersions)} old versions`),
            tile("Compacted at", store.compactRevision ? count(store.compactRevision) : "never",
                `${count(store.revision - store.compactRevision)} revisions are kept`),
            tile("Leases", count(store.leases), `with ${count(store.leasedKeys)} keys`));
        update(writers, card("Clients that write most", "All members · last 5 minutes", writerTable(cluster)));
    };
}

function usageRows(usage, order, prefix) {
    const rows = usage.rows.map(row => ({...row, total: row.bytes + row.historyBytes}));
    const sum = rows.reduce((sum, row) => sum + row.total, 0) || 1;
    const part = (tone, size) => {
        const node = element("i", {class: tone});
        node.style.width = `${size / sum * 100}%`;
        return node;
    };
    return rows.sort((a, b) => b[order] - a[order]).map(row => {
        const href = row.prefix.endsWith("/") ? address("store", {prefix: row.prefix}) : address("keys", {prefix});
        return [element("a", {class: "key", href}, keyName(row.prefix)),
            [`${Math.round(row.total / sum * 100)} %\u2002`,
                span("meter", part("accent", row.bytes), part("second", row.historyBytes))],
            span("accent", bytes(row.bytes)), span("second", bytes(row.historyBytes)), count(row.keys),
            count(row.revisions), rate(row.recentWrites / Math.max(1, usage.recentSeconds)), count(row.watchers)];
    });
}

function writerTable(cluster) {
    if (!cluster.isAdministrator) return empty("Only administrators on a client URL see other clients.");
    const writers = new Map();
    for (const writer of cluster.members.flatMap(member => member.report?.writers ?? [])) {
        const name = `${writer.address} ${writer.user}`;
        const old = writers.get(name) ?? {calls: 0, bytes: 0};
        writers.set(name, {...writer, calls: old.calls + writer.calls, bytes: old.bytes + writer.bytes});
    }
    if (!writers.size) return empty("No writes");
    return table(["Address", "User", "Requests", "Sent"], [...writers.values()].sort((a, b) => b.bytes - a.bytes).map(
        row => [span("key", row.address), keyName(row.user) || null, count(row.calls), bytes(row.bytes)]));
}
