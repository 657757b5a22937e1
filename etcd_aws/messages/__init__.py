"""The notices and prompts that commands build from what the clients return."""
