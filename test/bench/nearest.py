"""The baseline of BenchmarkVectors: nearest.py FILE DIMENSIONS RECORDS TENANTS.

The file has normalized float32 vectors: the records, and then the queries. Each line of the input has the number of a
query and a tenant, or -1 for all. The output has a line with the nanoseconds and the numbers of the 10 nearest records.
"""

import sys
import time

import numpy as np

dimensions, count, tenants = map(int, sys.argv[2:])
vectors = np.fromfile(sys.argv[1], dtype="<f4").reshape(-1, dimensions)
records, queries = vectors[:count], vectors[count:]
for line in sys.stdin:
    query, tenant = map(int, line.split())
    start = time.perf_counter_ns()
    scores = records @ queries[query]
    if tenant >= 0:
        scores[np.arange(count) % tenants != tenant] = -np.inf
    nearest = np.argpartition(scores, -10)[-10:]
    nearest = nearest[np.argsort(-scores[nearest])]
    print(time.perf_counter_ns() - start, *nearest, flush=True)
