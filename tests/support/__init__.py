"""Helpers that the Python tests and benchmarks share. The folder tests/ must be on the module path."""
