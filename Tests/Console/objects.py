"""Objects as an API server stores them."""


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def message(fields):
    """Encodes a dictionary from field numbers to values. A list is a repeated field."""
    result = b""
    for number, values in fields.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                result += varint(number << 3) + varint(value)
            else:
                data = value.encode() if isinstance(value, str) else message(value)
                result += varint(number << 3 | 2) + varint(len(data)) + data
    return result


def stored(version, kind, fields):
    return b"k8s\0" + message({1: {1: version, 2: kind}, 2: fields})


def deployment(name, generation):
    labels = {1: "app", 2: name}
    container = {1: name, 2: f"registry.example.com/shop/{name}:1.{generation}.0", 6: {3: 8080, 4: "TCP"},
                 8: {1: {1: "memory", 2: {1: "256Mi"}}}, 14: "IfNotPresent"}
    return stored("apps/v1", "Deployment", {
        1: {1: name, 3: "shop", 7: generation, 8: {1: 1_760_000_000}, 11: labels},
        2: {1: 2 * generation, 2: {1: labels}, 3: {1: {11: labels}, 2: {2: container, 3: "Always"}}}})
