"""Faults of all kinds, one round after the other, on one cluster. `E2E_ROUNDS` and `E2E_SEED` say how many, and which."""

import os

from harness.registry import breadth, case
from harness.rounds import Rounds
from harness.voters import IN_SYNC, QUORUM

ROUNDS = int(os.environ.get("E2E_ROUNDS", "10"))
SEED = int(os.environ.get("E2E_SEED", "1"))


@breadth
@case(nodes=3, only_chronik=True, settings=IN_SYNC, timeout_s=120 + 60 * ROUNDS)
def rounds_of_faults(cx):
    print(Rounds(cx, SEED).run(ROUNDS))


@breadth
@case(nodes=3, only_chronik=True, settings=QUORUM, timeout_s=120 + 60 * ROUNDS)
def rounds_with_quorum_commit(cx):
    print(Rounds(cx, SEED).run(ROUNDS))
