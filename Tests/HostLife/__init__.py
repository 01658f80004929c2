"""The life test for hosts: see docs/internals/testing.md."""
