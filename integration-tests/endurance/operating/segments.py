"""Reads the records of a partition's folder, without any code of the broker."""

import gzip
import io
import struct

from .audit import Record

BATCH_HEADER = struct.Struct(">qiibIhiqqqhii")
LENGTH_END = 12
GZIP = 1
TRANSACTION_BITS = 0x30


def read_varint(stream):
    value = shift = 0
    while True:
        (byte,) = stream.read(1)
        value, shift = value | (byte & 0x7F) << shift, shift + 7
        if byte < 0x80:
            return value >> 1 ^ -(value & 1)


def parse_segment(data):
    """Yields the records of all whole batches, with the markers of transactions."""
    position = 0
    while position + BATCH_HEADER.size <= len(data):
        base, length, leader_epoch, _, _, attributes, _, time, _, *producer, count = BATCH_HEADER.unpack_from(data, position)
        body, position = data[position + BATCH_HEADER.size : position + LENGTH_END + length], position + LENGTH_END + length
        if position > len(data):
            return
        records = io.BytesIO(gzip.decompress(body) if attributes & GZIP else body)
        for _ in range(count):
            fields = io.BytesIO(records.read(read_varint(records))[1:])
            own_time, offset = time + read_varint(fields), base + read_varint(fields)
            key = fields.read(max(0, read_varint(fields)))
            yield Record(offset, None, key, (leader_epoch, attributes & TRANSACTION_BITS, producer, own_time, fields.read()))


def read_folder(folder, start):
    return [record for file in sorted(folder.glob("*.log")) for record in parse_segment(file.read_bytes()) if record.offset >= start]
