// ChunkContext: the references that most chunk-managing components of the metaserver need.
#pragma once

#include "metaserver/db/options.h"

namespace shoal::meta {

class Background;
class ChunkRecords;
class Chunkservers;
class ChunkWriters;
class ClientKeys;
class Commit;
class Driver;
class HandIn;
class Journal;
class PolicyTable;
class Primacy;
class Sessions;
class Store;
class TransferScheduler;
struct ChunkMetrics;
struct KnownDamage;
struct Life;
struct Totals;

// The shared dependencies of the components that manage chunks. A component derives from it privately, and takes any
// other components as constructor arguments. Everything referenced here outlives them. Namespace thread; made by
// ChunkService.
struct ChunkContext {
  Background& background_;
  const MetaServerOptions& options_;
  Driver& driver_;
  Store& store_;
  Commit& commit_;
  Journal& journal_;
  Sessions& sessions_;
  HandIn& hand_in_;
  ClientKeys& client_keys_;
  const Primacy* primacy_;  // null: there are no standbys

  // These come from the FileSystem object.
  const Life& life_;
  const Totals& totals_;
  const PolicyTable& policies_;
  const uint32_t& default_copies_;
  const SteadyTime started_;

  Chunkservers& servers_;
  KnownDamage& damage_;
  ChunkRecords& records_;
  const ChunkWriters& writers_;
  ChunkMetrics& counters_;
  TransferScheduler& scheduler_;
};

}  // namespace shoal::meta
