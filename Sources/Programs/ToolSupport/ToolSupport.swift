// ToolSupport: code that `martletctl` and `martlet-bench` share: errors with exit codes, standard streams, durations,
// tables, and Kubernetes manifests.
//
// Owner thread: none. All types are values.
