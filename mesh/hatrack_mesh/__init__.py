"""Carries lines between a Unix socket on the bridge and one on a machine behind a radio. It does not read them."""

# rns uses this module without importing it.
import importlib.util  # noqa: F401
