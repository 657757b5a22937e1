"""Real applications as clients of a lab, configured from the recipes in docs/client-recipes.md."""
