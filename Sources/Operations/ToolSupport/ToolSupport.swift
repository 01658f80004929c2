// ToolSupport contains the code that the operations and the programs share: errors with exit codes, standard streams,
// signals, tables and etcdctl's output formats.
//
// Owner thread: none. The types are values, and the process-wide state of `Output` and `Interruption` is atomic.
//
// Invariants:
// - Scripts parse etcdctl's formats and exit codes, so these do not change.
// - `Printer` and the tables only format. `Output` does the writing.
// - Table cells, error messages and text for `Output.write(text:)` have their control characters escaped.
