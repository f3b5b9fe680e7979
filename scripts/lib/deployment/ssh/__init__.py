"""Logs in to the servers, and calls the shell functions there."""
