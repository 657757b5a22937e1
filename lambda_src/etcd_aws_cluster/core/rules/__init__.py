"""The rules that decide on an action. ``planner.py`` has their order."""
