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
// Sweden writes the year first, as martletctl does.
export const localTime = milliseconds => new Date(milliseconds).toLocaleString("sv-SE", {timeZoneName: "short"});
// The histograms of disk operations do not resolve shorter times.
export const diskTime = seconds => seconds === null ? null : seconds <= 0.001 ? "< 1 ms" : duration(seconds);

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
