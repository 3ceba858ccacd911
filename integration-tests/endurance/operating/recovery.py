"""The operator's uses of kafka-recover.sh. No remedy needs a restart, and no copy is removed by hand."""

import re

from .site import wait_for


def accept_loss(site, topic, number):
    """Returns whether the partition no longer waits. The command refuses if the partition has changed since its look."""
    output = site.kafka_once("recover", "--topic", topic, "--partition", number, "--accept-loss", "--execute", statuses=(0, 1))
    return bool(re.search(r"Done\.|there is nothing to do|no such topic", output))


def restore(site, topic, topic_id):
    site.kafka("recover", "--topic", topic, "--restore", "--topic-id", topic_id, "--execute")


def remove_copy(site, topic, path):
    """The broker keeps a folder that is no copy, for example because another lane has assigned its partition again."""
    site.kafka_once("recover", "--topic", topic, "--remove-copies", "--path", path, "--execute", statuses=(0, 1))


def remove_copies(site, topic, pattern):
    """Removes the copies of a topic whose paths in a log directory match a pattern."""

    def find_problem():
        for folder in site.find_folders(pattern):
            remove_copy(site, topic, folder)
        return (left := site.find_folders(pattern)) and f"kafka-recover.sh does not remove {left}"

    wait_for(find_problem)


def remove_all_copies(site):
    site.kafka("recover", "--all-topics", "--remove-copies", "--execute")
