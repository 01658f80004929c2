/// The fields of Kubernetes' built-in kinds, as a text that the library's decoder and the console's page both read.
/// `scripts/kubernetes-fields` generates it.
///
/// The table consists of words. A word without a colon begins a message, and is `API-VERSION.NAME`. Each other word is
/// a field of that message: `NUMBER:JSON-NAME:TYPE`. A field without a name is inlined.
///
/// - Before the type, `*` marks a pointer, `[]` a list, and `{}` a map.
/// - After the type, `?` stands for Go's `omitempty`, and `!` for `omitzero`.
/// - A type with a capital letter is a message. Without an API version, it has that of the enclosing message.
/// - The other types are `string`, `bytes`, `bool`, `int`, `time`, `microtime`, `quantity`, `intorstring`, `json`, and
///   `strings`, which is a list inside a map.
package enum KubernetesFields {}
