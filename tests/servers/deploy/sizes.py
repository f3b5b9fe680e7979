"""For scripts/dev/release-times: publishes so many files of 4 KiB to one local folder, with one of them changed."""

import os
import resource
import statistics
import sys
import tempfile
import time

from local_site import LocalSite, put

count = int(sys.argv[1])
with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
    site = LocalSite(folder, ("/usr/bin/time", "-f", "%M", "-o", f"{folder}/peak", "sh"))
    site.add_server()
    for number in range(count):
        put(site.source / f"vendor/package-{number // 30}/src/Class{number}.php", os.urandom(2048).hex())

    # From the sixth release on, each also prunes one.
    times = []
    for number in range(8):
        put(site.source / "index.php", str(number))
        began = time.monotonic()
        assert site.publish(run="true"), site.said
        times.append(time.monotonic() - began)

    peaks = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss, int((site.folder / "peak").read_text().split()[-1])
    print(f"row\t{count:,}\t{statistics.median(times[5:]):.1f} s", *(f"{kib >> 10} MiB" for kib in peaks), sep="\t")
