"""What the controller stores between its runs. Earlier and later releases read it too."""
