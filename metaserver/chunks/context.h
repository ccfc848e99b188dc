// ChunkContext: what most parts that look after chunks work with.
#pragma once

#include "metaserver/db/options.h"

namespace shoal::meta {

class Background;
class Chunkservers;
class Commit;
class Driver;
class Journal;
class Sessions;
class Store;
class TransferScheduler;
struct ChunkMetrics;
struct Life;

// A part derives from it privately, and takes the other parts that it needs as arguments of its constructor. All that
// it refers to outlives the parts. Namespace thread; made by ChunkService.
struct ChunkContext {
  Background& background_;
  const MetaServerOptions& options_;
  Driver& driver_;
  Store& store_;
  Commit& commit_;
  Journal& journal_;
  Sessions& sessions_;
  const Life& life_;
  Chunkservers& servers_;
  ChunkMetrics& counters_;
  TransferScheduler& scheduler_;
};

}  // namespace shoal::meta
