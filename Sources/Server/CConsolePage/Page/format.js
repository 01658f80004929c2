// Numbers and keys as text.

function scaled(value, units) {
    const [size, name] = units.find(([size]) => value >= size) ?? units.at(-1);
    return `${Number((value / size).toFixed(value / size < 10 ? 1 : 0))}${name}`;
}

export const count = value => value.toLocaleString("en-US");
export const rate = value => scaled(value, [[1e6, "M"], [1e3, "k"], [1, ""]]);
export const bytes = value => scaled(value, [[1e12, " TB"], [1e9, " GB"], [1e6, " MB"], [1e3, " kB"], [1, " B"]]);
export const duration = seconds =>
    scaled(seconds, [[86400, " d"], [3600, " h"], [60, " min"], [1, " s"], [1e-3, " ms"], [1e-6, " µs"]]);
// The histograms of disk operations do not resolve shorter times.
export const diskTime = seconds => seconds === null ? null : seconds <= 0.001 ? "< 1 ms" : duration(seconds);

/** A time in the browser's zone, such as 2026-01-31 20:00:05 +0100, which martletctl's flags read back. */
export function localTime(milliseconds) {
    const time = new Date(milliseconds);
    const day = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map(part => String(part).padStart(2, "0"));
    // ECMAScript prescribes this form, whereas that of a locale depends on the browser's version.
    const [clock, zone] = time.toTimeString().split(" ");
    return `${day.join("-")} ${clock} ${zone.replace("GMT", "")}`;
}

/** Shows the escaped UTF-8 in a key as letters. Control characters and invisible ones stay escaped. */
export function keyName(key) {
    return key.replace(/(%[89A-F][0-9A-F])+/g, escapes => {
        try {
            return decodeURIComponent(escapes).replace(/[\p{C}\p{Z}]/gu, encodeURIComponent);
        } catch {
            return escapes;
        }
    });
}
