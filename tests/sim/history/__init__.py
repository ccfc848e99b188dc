"""Runs random calls and faults ("histories") on a simulated cluster, and checks them: docs/internals/simulator.md."""
