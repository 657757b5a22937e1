"""Fakes of etcd, AWS and the clock. tests/contract runs the same tests against these fakes and what they replace."""
