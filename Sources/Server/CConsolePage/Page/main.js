// The frame of the console: pages, theme, signing in, and the cluster's report that all pages share.
import {hasToken, read, repeat, signIn, signOut} from "./api.js";
import {clusterPage} from "./cluster.js";
import {badge, update} from "./dom.js";
import {keyName} from "./format.js";
import {keysPage} from "./keys.js";
import {storePage} from "./store.js";

// A page fills `main`, and works until its signal aborts. It may return a function that takes the cluster's reports.
const pages = new Map([["cluster", clusterPage], ["store", storePage], ["keys", keysPage]]);
const find = selector => document.querySelector(selector);
const main = find("main");
const form = find("#sign-in");
let cluster, showCluster, pageEnd;

function openPage() {
    pageEnd?.abort();
    pageEnd = new AbortController();
    main.replaceChildren();
    if (!cluster) return;
    const [wanted, query] = location.hash.slice(1).split("?");
    const name = pages.has(wanted) ? wanted : "cluster";
    for (const link of find("header nav").children) link.ariaCurrent = link.hash === `#${name}` ? "page" : null;
    showCluster = pages.get(name)(main, new URLSearchParams(query), pageEnd.signal);
    showCluster?.(cluster);
}

function showHeader() {
    const own = cluster.members.find(member => member.id === cluster.observer);
    const problems = cluster.findings.filter(finding => finding.severity !== "note");
    const health = problems.length ? `${problems.length} problem${problems.length > 1 ? "s" : ""}` : "Healthy";
    const user = cluster.user && `${keyName(cluster.user)} on `;
    update(find("#identity"), new Text(`${user}${own?.name || cluster.observer} · cluster ${cluster.id}`));
    update(find("#health"), badge(problems[0]?.severity ?? "good", health));
    find("#sign-out").hidden = !hasToken();
    document.title = `Martlet: ${health}`;
}

function askForUser() {
    signOut();
    cluster = undefined;
    openPage();
    for (const part of ["#identity", "#health"]) find(part).replaceChildren();
    find("#sign-out").hidden = find("#offline").hidden = true;
    document.title = "Martlet";
    form.hidden = false;
    form.elements.user.focus();
}

async function refresh() {
    if (!form.hidden) return;
    const isFirst = !cluster;
    try {
        cluster = await read("cluster", {}, AbortSignal.timeout(4000));
    } catch (error) {
        if (error.status === 401) return askForUser();
        update(find("#offline"), new Text(`This member does not respond, so the figures are old. ${error.message}`));
        update(find("#health"), badge("critical", "No response"));
        document.title = "Martlet: No response";
        find("#offline").hidden = false;
        return;
    }
    find("#offline").hidden = true;
    showHeader();
    if (isFirst) openPage();
    else showCluster?.(cluster);
}

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");
function applyTheme() {
    document.documentElement.dataset.theme = localStorage.getItem("theme") ?? (systemIsDark.matches ? "dark" : "light");
    dispatchEvent(new Event("themechange"));
}
systemIsDark.onchange = applyTheme;
find("#theme").onclick = () => {
    localStorage.setItem("theme", document.documentElement.dataset.theme === "dark" ? "light" : "dark");
    applyTheme();
};

form.onsubmit = async event => {
    event.preventDefault();
    try {
        await signIn(form.elements.user.value, form.elements.password.value);
        location.reload();
    } catch (error) {
        form.querySelector("[role=alert]").textContent = error.message;
    }
};
find("#sign-out").onclick = () => {
    signOut();
    location.reload();
};

addEventListener("keydown", event => {
    if (event.target.matches("input, select") || event.ctrlKey || event.altKey || event.metaKey) return;
    find("header nav").children[event.key - 1]?.click();
    if (event.key === "/" && find("#prefix")) {
        event.preventDefault();
        find("#prefix").select();
        find("#prefix").focus();
    }
});
addEventListener("hashchange", () => {
    openPage();
    main.focus({preventScroll: true});
});
applyTheme();
repeat(refresh, () => 1000);
