"""The operator of the endurance test. shift.py runs a plan of schedule.py, and audit.py judges it.

- Five lanes work at the same time, so a throttled move meets deletions, backups and accidents.
- The operator repeats a command only if an accident or a change of its topics has overlapped it.
- A power cut waits for the checkpoint of the last deletion of records. The test restarts librdkafka's members when they
  crash, or keep the leader epochs of a deleted topic.
"""
