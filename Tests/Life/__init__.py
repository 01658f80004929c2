"""The life test: a seeded series of mishaps and commands on real members. docs/internals/testing.md describes it."""
