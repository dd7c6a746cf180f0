"""Writes a sparse ZIP file of COUNT videos, each padded to 128 MiB: large-archive.py CLIP COUNT OUTPUT"""
import io
import struct
import sys
import zipfile

ZEROS = bytes(1 << 20)
MEBIBYTES = 128


class SparseFile(io.FileIO):
    def write(self, data):
        if data != ZEROS:
            return super().write(data)
        self.seek(len(data), io.SEEK_CUR)
        return len(data)


clip, count, output = sys.argv[1:]
with open(clip, "rb") as source:
    start = source.read() + struct.pack(">I4s", 8 + MEBIBYTES * len(ZEROS), b"free")
with SparseFile(output, "w") as file, zipfile.ZipFile(file, "w") as archive:
    for number in range(int(count)):
        info = zipfile.ZipInfo(f"Video {number}.mp4", (2024, 3, 1, 10, number, 0))
        info.compress_type = zipfile.ZIP_DEFLATED if number % 18 == 1 else zipfile.ZIP_STORED
        with archive.open(info, "w") as entry:
            entry.write(start)
            for _ in range(MEBIBYTES):
                entry.write(ZEROS)
