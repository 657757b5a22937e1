"""What follows from one observation: the view of the cluster, its diagnosis and the remedies."""
