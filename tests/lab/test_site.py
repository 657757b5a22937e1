"""No two labs get the same network, even if they start at once in different clones."""

from lab import Lab
from lab.site import reserve_network
from lab.starter import Starter


def next_network():
    cidr, reservation = reserve_network()
    reservation.close()
    return cidr


def test_a_network_is_reserved_before_the_local_aws_starts_and_while_it_runs(tmp_path, monkeypatch):
    start_aws = Starter.start_aws
    other_networks = []

    def start_aws_after_another_lab_has_chosen(*arguments):
        other_networks.append(next_network())
        start_aws(*arguments)

    monkeypatch.setattr(Starter, "start_aws", start_aws_after_another_lab_has_chosen)

    with Lab(tmp_path, simulated_hosts=False) as lab:
        other_networks.append(next_network())

        assert lab.state.cidr not in other_networks
