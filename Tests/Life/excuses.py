"""What an event may cost. Whatever a member does or needs beyond that is a false alarm."""
import enum


class May(enum.Flag):
    NOTHING = 0
    # The member ends, and runs again when its service manager starts it.
    EXIT = enum.auto()
    # It repairs its store or recovers its log from the others.
    REPAIR = enum.auto()
    # It refuses to start while the cause lasts.
    STAY_DOWN = enum.auto()
    # The operator must give up its files, or replace it.
    NEED_REBUILD = enum.auto()
    NEED_RESTORE = enum.auto()
    NEED_ACCEPTED_LOSS = enum.auto()
    NEED_NEW_URL = enum.auto()
    # Its disk is full, and the operator may have to disarm the alarm.
    LACK_SPACE = enum.auto()
    # Its clock puts the end of its certificates near, or in the past.
    MISTRUST_CERTIFICATES = enum.auto()
    # It belongs to another cluster than the others for a while.
    BE_APART = enum.auto()


# A member with one of these excuses may refuse to start.
STOPPING = May.STAY_DOWN | May.NEED_REBUILD | May.NEED_RESTORE
# These critical findings only say that members are absent, which every event may cause while it lasts.
ABSENCE_FINDINGS = {"unreachable", "quorum-lost", "quorum-at-risk", "no-leader"}
# Any other one needs its excuse.
FINDING_EXCUSES = {
    "repairing": May.REPAIR,
    "recovering": May.REPAIR,
    "disk-space": May.LACK_SPACE,
    "quota": May.LACK_SPACE,
    "certificate-ends": May.MISTRUST_CERTIFICATES,
    "clusters-differ": May.BE_APART,
    "cluster-split": May.BE_APART,
}
# The commands that the operator runs when the doctor advises them.
COMMAND_EXCUSES = {
    "martletctl member update": May.NEED_NEW_URL,
    "martletctl alarm disarm": May.LACK_SPACE,
}
