"""The manual's table of AWS's quotas."""

from tools import quotas


def test_the_table_of_quotas_matches_the_template():
    assert quotas.PAGE.read_text("utf-8") == quotas.render(quotas.production_template()), "run: make reference"
