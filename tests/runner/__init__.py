"""The modules with which tools/test selects, prepares and isolates tests, and searches for bugs with new seeds."""
