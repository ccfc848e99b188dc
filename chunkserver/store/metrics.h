// The metrics of a chunkserver, by name in one place.
#pragma once

#include "common/base/metrics.h"

namespace shoal {

// References into a Metrics, which outlives them. Any thread.
struct ChunkMetrics {
  explicit ChunkMetrics(Metrics& m)
      : reads(m.counter("shoal_chunkserver_reads_total", "Read requests answered")),
        read_bytes(m.counter("shoal_chunkserver_read_bytes_total", "Bytes read by requests")),
        reads_cached(m.counter("shoal_chunkserver_reads_cached_total",
                               "Reads answered from the page cache without a disk thread")),
        writes(m.counter("shoal_chunkserver_writes_total", "Writes applied to a replica")),
        write_bytes(m.counter("shoal_chunkserver_written_bytes_total", "Bytes written to replicas")),
        direct_bytes(m.counter("shoal_chunkserver_direct_bytes_total", "Bytes for which direct I/O was tried")),
        forwards(m.counter("shoal_chunkserver_forwarded_writes_total", "Writes forwarded to the next replica")),
        syncs(m.counter("shoal_chunkserver_syncs_total", "Replica files synced")),
        corrupt_blocks(m.counter("shoal_chunkserver_corrupt_blocks_total",
                                 "Headers, table pages and blocks that did not match their checksums")),
        accepted_blocks(
            m.counter("shoal_chunkserver_accepted_blocks_total",
                      "Blocks being written during a power failure and good on no replica, accepted as they are")),
        healed_blocks(
            m.counter("shoal_chunkserver_healed_blocks_total", "Damaged blocks restored from other replicas")),
        bad_replicas(m.counter("shoal_chunkserver_bad_replicas_total", "Replicas reported to the metaserver as bad")),
        payload_mismatches(
            m.counter("shoal_chunkserver_payload_mismatches_total", "Writes that were damaged in transit")),
        copied_bytes(m.counter("shoal_chunkserver_copied_bytes_total", "Bytes copied from other chunkservers")),
        batches(m.counter("shoal_chunkserver_order_batches_total", "Batches of orders from the metaserver")),
        batched_orders(m.counter("shoal_chunkserver_batched_orders_total", "Orders that came in batches")),
        built_bytes(m.counter("shoal_chunkserver_built_bytes_total",
                              "Bytes stored by coding and thawing chunks, and by rebuilding and moving parts")),
        sourced_bytes(m.counter("shoal_chunkserver_sourced_bytes_total",
                                "Bytes written by copying from replicas of other chunks")),
        scrubbed_bytes(m.counter("shoal_chunkserver_scrubbed_bytes_total", "Bytes read and verified by scrubbing")),
        scrubbed_replicas(m.counter("shoal_chunkserver_scrubbed_replicas_total", "Replicas verified by scrubbing")),
        scrub_errors(m.counter("shoal_chunkserver_scrub_errors_total", "Replicas found bad or missing by scrubbing")),
        refused_lease(m.counter("shoal_chunkserver_refused_lease_total",
                                "Requests refused because the server's lease had expired")),
        overloaded(m.counter("shoal_chunkserver_overloaded_total", "Requests refused because of overload")),
        read_latency(m.histogram("shoal_chunkserver_read_seconds", "Time from a client's read to its answer")),
        write_latency(m.histogram("shoal_chunkserver_write_seconds", "Time from a write to its answer")),
        sync_latency(m.histogram("shoal_chunkserver_sync_seconds", "Time spent in fdatasync")) {}

  Counter& reads;
  Counter& read_bytes;
  Counter& reads_cached;
  Counter& writes;
  Counter& write_bytes;
  Counter& direct_bytes;
  Counter& forwards;
  Counter& syncs;
  Counter& corrupt_blocks;
  Counter& accepted_blocks;
  Counter& healed_blocks;
  Counter& bad_replicas;
  Counter& payload_mismatches;
  Counter& copied_bytes;
  Counter& batches;
  Counter& batched_orders;
  Counter& built_bytes;
  Counter& sourced_bytes;
  Counter& scrubbed_bytes;
  Counter& scrubbed_replicas;
  Counter& scrub_errors;
  Counter& refused_lease;
  Counter& overloaded;
  Histogram& read_latency;
  Histogram& write_latency;
  Histogram& sync_latency;
};

}  // namespace shoal
