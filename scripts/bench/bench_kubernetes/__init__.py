"""The parts of scripts/bench/kubernetes and scripts/bench/nodes."""
