"""The baseline of BenchmarkSearch: Tantivy's BM25 with its English stemmer, on one thread.

The argument is a file with one document's text in each line. Each line of the input is a question, and its response
has the nanoseconds that the best 10 took, and their line numbers.
"""

import sys
import time

import tantivy

builder = tantivy.SchemaBuilder()
builder.add_unsigned_field("n", stored=True)
builder.add_text_field("text", stored=True, tokenizer_name="en_stem", index_option="freq")
index = tantivy.Index(builder.build())
writer = index.writer(heap_size=500_000_000, num_threads=1)
with open(sys.argv[1], encoding="utf-8") as texts:
    for n, text in enumerate(texts):
        document = tantivy.Document(text=text)
        document.add_unsigned("n", n)
        writer.add_document(document)
writer.commit()
writer.wait_merging_threads()
index.reload()
searcher = index.searcher()

for question in sys.stdin:
    start = time.perf_counter_ns()
    hits = searcher.search(index.parse_query(question, ["text"]), 10, count=False).hits
    found = [searcher.doc(address)["n"][0] for _, address in hits]
    print(time.perf_counter_ns() - start, *found, flush=True)
