// Namespace: the metaserver components that operations on names and attributes use.
#pragma once

#include "metaserver/txn/component.h"

namespace shoal::meta {

class ChunkHooks;
class Commit;
class Driver;
class Leases;
class Mode;
class Sessions;
class Store;

// References to the metaserver's components, passed first to each operation that needs more than its View of the
// records. Owner: Core; namespace thread.
class Namespace final : public Component {
 public:
  Namespace(Driver& driver, Store& store, Commit& commit, Sessions& sessions, Leases& leases, Mode& mode,
            ChunkHooks& chunks)
      : driver(driver), store(store), commit(commit), sessions(sessions), leases(leases), mode(mode), chunks(chunks) {}
  // Registers all operations of ops.h.
  void Register() override;

  Driver& driver;
  Store& store;
  Commit& commit;
  Sessions& sessions;
  Leases& leases;
  Mode& mode;
  ChunkHooks& chunks;
};

}  // namespace shoal::meta
