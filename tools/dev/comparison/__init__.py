"""The parts of tools/compare. tools/speed shares `builds` and `commands`."""
