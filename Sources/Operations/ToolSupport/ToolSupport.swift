// ToolSupport: code that the operations and the programs share: errors with exit codes, standard streams, durations
// and tables.
//
// Owner thread: none. All types are values.
