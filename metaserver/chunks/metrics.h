// ChunkMetrics: the counters of recoveries, repairs and drops.
#pragma once

#include "common/base/metrics.h"

namespace shoal::meta {

// They live in the Metrics that are given. Any thread.
struct ChunkMetrics {
  explicit ChunkMetrics(Metrics& metrics)
      : bad_replicas(metrics.counter("shoal_metaserver_bad_replicas_total", "Replicas reported as bad")),
        recoveries(metrics.counter("shoal_metaserver_recoveries_total", "Chunk versions raised by recoveries")),
        replicated_chunks(metrics.counter("shoal_metaserver_replicated_chunks_total", "Replicas copied for repair")),
        replicated_bytes(metrics.counter("shoal_metaserver_replicated_bytes_total", "Bytes copied for repair")),
        unshared_bytes(metrics.counter("shoal_metaserver_copy_on_write_bytes_total",
                                       "Bytes copied before a shared chunk was written")),
        dropped_replicas(
            metrics.counter("shoal_metaserver_dropped_replicas_total", "Replicas deleted by chunkservers")),
        unknown_replicas(
            metrics.gauge("shoal_metaserver_unknown_replicas", "Unknown replicas found in the last inventories")) {}

  Counter& bad_replicas;  // reported
  Counter& recoveries;
  Counter& replicated_chunks;
  Counter& replicated_bytes;
  Counter& unshared_bytes;
  Counter& dropped_replicas;
  Gauge& unknown_replicas;
};

}  // namespace shoal::meta
