"""Installs or changes picored on all servers. `steps` has the order."""
