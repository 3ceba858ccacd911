"""The names and sizes of the plans with many topics."""

HEALING, ALARMS = "topics", "false-alarms"
DEFAULT_TOPICS = {HEALING: 200, ALARMS: 24}
