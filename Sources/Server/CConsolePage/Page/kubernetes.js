// The fields of Kubernetes' protobuf messages. The server supplies the table, which KubernetesFields.swift describes.
import table from "./kubernetes-fields.js";

/** The message for a kind that the table lacks. Every kind has its metadata in field 1. */
export const UNKNOWN_KIND = "unknown.Object";

const messages = new Map();
let fields, apiVersion;
for (const word of `${table} ${UNKNOWN_KIND} 1:metadata:meta.ObjectMeta`.split(/\s+/)) {
    const field = word.match(/^(\d+):(.*):(\W*)(.*?)([?!]*)$/);
    if (field) {
        const [, number, name, form, type, omission] = field;
        const fullType = type.replace(/^(?=[A-Z])/, `${apiVersion}.`);
        fields.set(Number(number), {name, form, type: fullType, omitsZero: omission !== "" && form === ""});
    } else {
        fields = new Map();
        apiVersion = word.slice(0, word.lastIndexOf("."));
        messages.set(word, fields);
    }
}

/** The fields of a message by number; undefined for an unknown message. */
export const messageFields = name => messages.get(name);
