// This target has no code. It depends on the programs in `MARTLET_PROGRAMS`, so that one `swift build` compiles them
// all.
