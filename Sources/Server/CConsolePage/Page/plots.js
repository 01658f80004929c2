// Plots the member's history with dygraphs.
import {read, repeat} from "./api.js";
import {box, element, empty, small, span, update} from "./dom.js";
import {bytes, diskTime, duration, rate} from "./format.js";

// dygraphs sets its axis labels as markup. The policy lets only plain text through.
window.trustedTypes?.createPolicy("default", {createHTML: text => /[<&]/.test(text) ? null : text});

// Each series has a column of the history, a label, a colour, and perhaps a format of its own.
const PLOTS = [
    {title: "Per second", format: rate, series: [
        ["writes", "writes", "accent"], ["reads", "reads", "second"], ["events", "watch events", "warning"]]},
    {title: "Write latency", format: duration, series: [
        ["writeP50", "p50", "accent"], ["writeP99", "p99", "second"], ["syncP99", "fsync p99", "warning", diskTime]]},
    {title: "Read latency", format: duration, series: [["readP50", "p50", "accent"], ["readP99", "p99", "second"]]},
    {title: "Store size", format: bytes, series: [["usedBytes", "used", "accent"], ["quota", "quota", "critical"]]},
    {title: "Watchers", format: rate, isCount: true, series: [
        ["watchers", "all", "accent"], ["slowWatchers", "behind", "warning"]]},
    {title: "Leader changes", format: rate, isCount: true, series: [["changesSoFar", "in this span", "accent"]]},
];

const colour = name => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

class Plot {
    constructor(definition) {
        Object.assign(this, definition);
        this.legend = box("legend");
        this.area = element("div", {class: "plot", role: "img", "aria-label": `Plot: ${this.title}`});
        this.node = box("card", box("bar", element("h3", {}, this.title), this.legend), this.area);
    }

    showLegend(sample) {
        update(this.legend, ...this.series.map(([column, label, tone, format = this.format]) =>
            span(tone, `${label} `, element("b", {}, sample[column] === null ? "–" : format(sample[column])))));
    }

    draw(samples) {
        if (samples.length < 2) return this.graph || update(this.area, empty("Waiting for the first samples"));
        const file = samples.map(row => [new Date(row.time * 1000), ...this.series.map(([name]) => row[name])]);
        const highest = Math.max(this.isCount ? 2 : 0, ...file.flatMap(row => row.slice(1)));
        const label = value => value === 0 ? "0" : this.isCount && value % 1 ? "" : this.format(value);
        const options = {
            labels: ["time", ...this.series.map(([column]) => column)],
            colors: this.series.map(([, , tone]) => colour(tone)),
            series: {[this.series[0][0]]: {fillGraph: true}, quota: {strokePattern: [5, 4]}},
            valueRange: [0, highest * 1.15 || 1], stepPlot: this.isCount, strokeWidth: 1.75, fillAlpha: 0.1,
            gridLineColor: colour("line"), gridLineWidth: 1, axisLineColor: colour("line"), axisLabelFontSize: 11,
            axes: {x: {drawGrid: false, pixelsPerLabel: 70}, y: {axisLabelFormatter: label, pixelsPerLabel: 20}},
            interactionModel: {},
            highlightCallback: (event, time, points, row) => this.showLegend(samples[row]),
            unhighlightCallback: () => this.showLegend(samples.at(-1)),
        };
        if (this.graph) this.graph.updateOptions({...options, file});
        else this.graph = new Dygraph(this.area, file, options);
        this.showLegend(samples.at(-1));
    }
}

export function showPlots(main, quotaBytes, signal) {
    if (!window.Dygraph) {
        return main.append(box("card", empty(
            "This server was built without its plot library. Use make build, which installs libjs-dygraphs.")));
    }
    // The library's legend needs inline styles, which the content security policy forbids.
    Dygraph.PLUGINS = [Dygraph.Plugins.Axes, Dygraph.Plugins.Grid];
    const plots = PLOTS.map(definition => new Plot(definition));
    const range = element("select", {"aria-label": "Time span", onchange: refresh},
        [5, 15, 60].map(minutes => element("option", {value: minutes * 60}, `Last ${minutes} minutes`)));
    main.append(
        box("bar", element("h2", {}, "Activity of this member ", small("one sample every 5 s")), range),
        box("plots", plots.map(plot => plot.node)));

    async function refresh() {
        // The page's frame reports a member that does not answer.
        const history = await read("history", {seconds: range.value}, signal).catch(() => null);
        if (!history || signal.aborted) return;
        let changes = 0;
        const samples = history.rows.map(row => {
            const sample = Object.fromEntries(history.columns.map((name, column) => [name, row[column]]));
            changes += sample.leaderChanges;
            return {...sample, quota: quotaBytes() || null, changesSoFar: changes};
        });
        for (const plot of plots) plot.draw(samples);
    }
    addEventListener("themechange", refresh, {signal});
    signal.addEventListener("abort", () => plots.forEach(plot => plot.graph?.destroy()));
    repeat(refresh, () => 2500, signal);
}
