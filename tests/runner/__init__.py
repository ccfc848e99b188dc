"""What tools/test runs the tests with."""
