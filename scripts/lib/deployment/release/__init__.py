"""Runs commands and publishes folders, on one server after the other."""
