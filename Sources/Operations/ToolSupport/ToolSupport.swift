// ToolSupport: code that the operations and the programs share: errors with exit codes, standard streams, durations,
// tables, and Kubernetes manifests.
//
// Owner thread: none. All types are values.
