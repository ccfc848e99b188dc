// ChunkMetrics: the counters of recoveries, repairs and replica deletions.
#pragma once

#include "common/base/metrics.h"

namespace shoal::meta {

// References to the metaserver's chunk counters, which the Metrics passed to the constructor owns. Usable from any
// thread.
struct ChunkMetrics {
  explicit ChunkMetrics(Metrics& metrics)
      : bad_replicas(metrics.counter("shoal_metaserver_bad_replicas_total", "Replicas reported as bad")),
        recoveries(metrics.counter("shoal_metaserver_recoveries_total", "Chunk versions raised by recoveries")),
        replicated_chunks(metrics.counter("shoal_metaserver_replicated_chunks_total", "Replicas copied for repair")),
        replicated_bytes(metrics.counter("shoal_metaserver_replicated_bytes_total", "Bytes copied for repair")),
        unshared_bytes(metrics.counter("shoal_metaserver_copy_on_write_bytes_total",
                                       "Bytes copied before a shared chunk was written")),
        coded_chunks(metrics.counter("shoal_metaserver_codings_total", "Chunks that were coded or recoded")),
        thawed_chunks(metrics.counter("shoal_metaserver_thaws_total", "Coded chunks that were turned into replicas")),
        rebuilt_parts(metrics.counter("shoal_metaserver_rebuilt_parts_total", "Parts made anew for repair")),
        built_bytes(metrics.counter("shoal_metaserver_built_bytes_total", "Bytes stored as parts, or made from parts")),
        dropped_replicas(
            metrics.counter("shoal_metaserver_dropped_replicas_total", "Replicas deleted by chunkservers")),
        inventories(metrics.counter("shoal_metaserver_inventories_total",
                                    "Comparisons of all replicas of a chunkserver with the metadata")),
        compared_replicas(metrics.counter("shoal_metaserver_inventory_compared_replicas_total",
                                          "Records of replicas that inventories have compared")),
        judged_replicas(metrics.counter("shoal_metaserver_inventory_differences_total",
                                        "Replicas that differed from their records in inventories")),
        unknown_replicas(
            metrics.gauge("shoal_metaserver_unknown_replicas", "Unknown replicas found in the last inventories")) {}

  Counter& bad_replicas;
  Counter& recoveries;
  Counter& replicated_chunks;
  Counter& replicated_bytes;
  Counter& unshared_bytes;
  Counter& coded_chunks;
  Counter& thawed_chunks;
  Counter& rebuilt_parts;
  Counter& built_bytes;
  Counter& dropped_replicas;
  Counter& inventories;
  Counter& compared_replicas;
  Counter& judged_replicas;
  Gauge& unknown_replicas;
};

}  // namespace shoal::meta
