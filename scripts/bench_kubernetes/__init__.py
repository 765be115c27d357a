"""The parts of scripts/bench-kubernetes."""
