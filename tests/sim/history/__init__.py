"""Random histories of a simulated cluster, and their checker. See docs/internals/simulator.md."""
