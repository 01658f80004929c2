"""The life test for hosts: see docs/internals/host-life-test.md."""
