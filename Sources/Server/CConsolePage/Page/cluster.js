// The page "Cluster": findings, members and plots. The server computes the findings.
import {badge, box, command, element, small, span, table, tile, update} from "./dom.js";
import {bytes, count, diskTime, duration, rate} from "./format.js";
import {showPlots} from "./plots.js";

export const ownReport = cluster => cluster.members.find(member => member.id === cluster.observer)?.report;

export function clusterPage(main, parameters, signal) {
    const state = main.appendChild(box("stack"));
    let own;
    showPlots(main, () => own?.store.quotaBytes, signal);
    return cluster => {
        own = ownReport(cluster);
        if (own) update(state, tiles(cluster, own), findings(cluster), members(cluster, own));
    };
}

const tone = (cluster, ...rules) => cluster.findings.find(finding => rules.includes(finding.rule))?.severity;

export function quotaTile(cluster) {
    const {usedBytes, quotaBytes} = ownReport(cluster).store;
    if (!quotaBytes) return tile("Store", bytes(usedBytes), "no quota");
    return tile("Quota used", `${Math.floor(usedBytes / quotaBytes * 100)} %`,
        `${bytes(usedBytes)} of ${bytes(quotaBytes)}`, tone(cluster, "quota"));
}

function tiles(cluster, own) {
    const leader = cluster.members.find(member => member.id === own.leader);
    const voters = cluster.members.filter(member => !member.isLearner).length;
    const sum = name => cluster.members.reduce((total, member) => total + (member.report?.[name] ?? 0), 0);
    return box("tiles",
        tile("Members", `${cluster.members.filter(member => member.answers).length} of ${cluster.members.length}`,
            `a quorum needs ${Math.floor(voters / 2) + 1}`, tone(cluster, "quorum-lost", "quorum-at-risk")),
        tile("Leader", leader?.name || own.leader || "none", `term ${own.term}`, own.leader ? "" : "critical"),
        quotaTile(cluster),
        tile("Writes per second", rate(own.writesPerSecond), `revision ${count(own.store.revision)}`),
        tile("Watchers", count(sum("watchers")), `${count(sum("slowWatchers"))} behind`, tone(cluster, "watches-lag")));
}

function findings(cluster) {
    const rows = cluster.findings.map(finding => box("finding",
        box("", badge(finding.severity, finding.severity)),
        box("", element("strong", {}, finding.problem), element("p", {}, finding.consequence,
            finding.rule === "quota" && [" ", element("a", {href: "#store"}, "See what fills it")])),
        box("", element("p", {}, finding.remedy),
            command(finding.command))));
    return element("section", {class: "card", id: "findings", "aria-label": "Findings"},
        rows.length ? rows : box("finding", box("", badge("good", "healthy")), "No problem found."));
}

function role(member, own) {
    if (!member.answers) return badge("critical", member.name ? "no response" : "unstarted");
    if (member.id === own.leader) return badge("accent", "leader");
    return badge("muted", member.isLearner ? "learner" : "follower");
}

function members(cluster, own) {
    const committed = Math.max(...cluster.members.map(member => member.report?.commitIndex ?? 0));
    const rows = cluster.members.map(member => {
        const alarms = own.alarms.filter(alarm => alarm.member === member.id);
        const head = [[element("strong", {}, member.name), " ", small(member.id)], role(member, own),
            alarms.length ? alarms.map(alarm => badge("critical", alarm.kind)) : span("muted", "none")];
        if (!member.report) return head;
        const {version, appliedIndex, store, disk, certificates, time, startTime, backupTime} = member.report;
        const left = Math.min(...certificates.map(certificate => certificate.endTime)) - time;
        return [...head, version, duration(time - startTime), count(committed - appliedIndex), bytes(store.fileBytes),
            disk.freeBytes && bytes(disk.freeBytes), diskTime(disk.syncP99Seconds), diskTime(disk.commitP99Seconds),
            left === Infinity ? null : left > 0 ? `in ${duration(left)}` : span("critical", "expired"),
            backupTime ? `${duration(Math.max(1, time - backupTime))} ago`
                : span("muted", member.report.backupIntervalSeconds ? "none yet" : "not scheduled")];
    });
    return element("section", {class: "card", id: "members", "aria-label": "Members"}, table(
        ["Member", "Role", "Alarms", "Version", "Uptime", "Lag", "Store file", "Disk free", "Fsync p99", "Commit p99",
            "Certificate expires", "Last backup"], rows));
}
