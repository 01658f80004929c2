// Turns a stored value into lines: Kubernetes' protobuf, JSON, text, or else hexadecimal.
import {messageFields, UNKNOWN_KIND} from "./kubernetes.js";

const DEPTH_MAX = 32;
const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, "0")).join(" ");
// Invisible characters could hide or reorder their neighbours.
const visible = line => line.replace(/[^\P{C}\t]/gu, character => `\\u{${character.codePointAt(0).toString(16)}}`);
const manager = (name, time) => ({name: visible(name).slice(0, 128), time: new Date(time).getTime() || 0});

function attempt(parse) {
    try {
        return parse();
    } catch {
        return undefined;
    }
}

function asText(bytes) {
    const text = attempt(() => new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(bytes));
    return /[\x00-\x08\x0b\x0c\x0e-\x1f]/.test(text ?? "") ? undefined : text;
}

/** Returns the format of a value, its lines, and for an object its kind and name as a title, and its managers. */
export function describe(bytes) {
    const head = String.fromCharCode(...bytes.subarray(0, 8));
    const text = asText(bytes);
    const value = head.startsWith("k8s\0") && attempt(() => kubernetesObject(bytes.subarray(4)))
        || text !== undefined && (attempt(() => jsonValue(text)) ?? {format: "text", lines: text.split("\n")})
        || {format: head === "k8s:enc:" ? "encrypted by the API server" : "binary", lines: dump(bytes)};
    return {
        format: value.format, title: visible(value.title ?? "").slice(0, 300), lines: value.lines.map(visible),
        isObject: Boolean(value.name) || head === "k8s:enc:", managers: value.managers ?? [],
    };
}

function dump(bytes) {
    return Array.from({length: Math.ceil(bytes.length / 16)}, (_, index) => {
        const row = bytes.subarray(index * 16, index * 16 + 16);
        return `${hex(row).padEnd(49)}${String.fromCharCode(...row).replace(/[^ -~]/g, ".")}`;
    });
}

/** Indents the text itself, because parsing and printing it would round large numbers. */
function jsonValue(text) {
    const {kind, metadata} = JSON.parse(text);
    let depth = 0;
    const newLine = () => "\n" + "  ".repeat(Math.min(depth, DEPTH_MAX));
    const indented = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, token => {
        const [opens, closes] = [token === "{" || token === "[", token === "}" || token === "]"];
        depth += opens - closes;
        if (closes) return newLine() + token;
        return opens || token === "," ? token + newLine() : token === ":" ? ": " : token.trim();
    });
    const title = kind && metadata?.name ? `${kind} ${metadata.name}` : "";
    const managers = attempt(() => metadata.managedFields.map(entry => manager(entry.manager, entry.time)));
    return {format: "JSON", title, name: metadata?.name, managers, lines: indented.split("\n")};
}

/** Reads a protobuf message as a map from field numbers to lists of integers or bytes. Throws if malformed. */
function fields(bytes) {
    const found = new Map();
    let position = 0;
    function take(count) {
        if (count < 0 || position + count > bytes.length) throw new RangeError("the message ends too early");
        position += count;
        return bytes.subarray(position - count, position);
    }
    function varint() {
        for (let value = 0n, shift = 0n; shift < 70n; shift += 7n) {
            const [byte] = take(1);
            value |= BigInt(byte & 127) << shift;
            if (byte < 128) return BigInt.asIntN(64, value);
        }
        throw new RangeError("a number is too long");
    }
    while (position < bytes.length) {
        const tag = Number(varint());
        const [number, type] = [tag >> 3, tag & 7];
        // Kubernetes' messages have no numbers of fixed width.
        if (number < 1 || (type !== 0 && type !== 2)) throw new RangeError("not a field");
        if (!found.has(number)) found.set(number, []);
        found.get(number).push(type === 0 ? varint() : take(Number(varint())));
    }
    return found;
}

const at = (bytes, ...path) =>
    path.reduce((bytes, number) => fields(bytes).get(number)?.[0] ?? new Uint8Array(), bytes);

/** The envelope has the API version and the kind in field 1, and the object in field 2. */
function kubernetesObject(envelope) {
    const [version, kind, name] = [[1, 1], [1, 2], [2, 1, 1]].map(path => asText(at(envelope, ...path)));
    const lines = messageLines(at(envelope, 2), [`${version}.${kind}`, UNKNOWN_KIND].find(messageFields), 0);
    lines.unshift(`apiVersion: ${version}`, `kind: ${kind}`);

    // Source: ObjectMeta (17 managedFields) and ManagedFieldsEntry (1 manager, 4 time) in apimachinery.
    const managers = attempt(() => fields(at(envelope, 2, 1)).get(17).map(
        entry => manager(scalar(at(entry, 1)), Number(at(entry, 4, 1)) * 1e3)));
    return {format: "protobuf", title: `${kind} ${name}`, name, managers, lines};
}

function messageLines(bytes, messageType, depth) {
    if (depth > DEPTH_MAX) throw new RangeError("nested too deeply");
    return [...fields(bytes)].flatMap(([number, values]) => {
        const field = messageFields(messageType).get(number);
        // The value of an unknown field may be secret.
        if (!field) return [`#${number}: (unknown field)`];

        const {name, type, form, omitsZero} = field;
        const show = value => shown(value, type, depth + 1);
        if (name === "") return values.flatMap(show);
        if (form === "{}") return entry(name, values.flatMap(pair => entry(scalar(at(pair, 1)), show(at(pair, 2)))));
        if (form === "[]" || values.length > 1) {
            const item = value => itemLines(show(value)).map((line, index) => (index ? "  " : "- ") + line);
            return entry(name, values.flatMap(item));
        }
        // Kubernetes also encodes the fields that are not set, unless they are pointers.
        const isUnset = form === "" && values[0].length === 0 || omitsZero && values[0] === 0n;
        if (isUnset) return [];
        return entry(name, show(values[0]));
    });
}

/** An empty element can mean a lot, such as a rule of a NetworkPolicy that allows everything. */
function itemLines(value) {
    if (Array.isArray(value) && value.length === 0) return ["{}"];
    return [value].flat();
}

function entry(name, value) {
    if (!Array.isArray(value)) return [`${name}: ${value}`];
    return value.length ? [`${name}:`, ...value.map(line => `  ${line}`)] : [`${name}: {}`];
}

const scalar = bytes => asText(bytes) ?? hex(bytes);

/** Returns a text, or the lines of a message or a long text. */
function shown(value, type, depth) {
    if (typeof value === "bigint") return type === "bool" ? String(value !== 0n) : String(value);
    if (type === "quantity" || type === "json") return scalar(at(value, 1));
    if (type === "strings") return (fields(value).get(1) ?? []).map(text => `- ${scalar(text)}`);
    if (type === "intorstring" && at(value, 1) === 1n) return scalar(at(value, 3));
    if (type === "intorstring") return String(Number(at(value, 2)));
    if (type === "time" || type === "microtime") {
        return new Date(Number(at(value, 1)) * 1e3 + Number(at(value, 2)) / 1e6).toISOString().replace(".000", "");
    }
    if (messageFields(type)) return messageLines(value, type, depth);

    const text = asText(value);
    if (text?.includes("\n")) return text.split("\n");
    return text ?? dump(value);
}
