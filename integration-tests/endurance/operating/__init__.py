"""The operator of the endurance test. shift.py runs a plan of schedule.py, and audit.py judges it."""
