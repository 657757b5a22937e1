"""The contracts between the command, the stack and the functions: names, payloads and stored formats."""
