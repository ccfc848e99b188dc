// CoreContext: what most components work with.
#pragma once

#include "metaserver/txn/environment.h"

namespace shoal::meta {

class Applier;
class BusyTable;
class Commit;
class Driver;
class Journal;
class Primacy;
class Store;
struct FileSystem;

// A component derives from it privately, and takes the other components that it needs as arguments of its constructor.
// All that it refers to outlives them. Namespace thread; made by Parts.
struct CoreContext {
  const Environment& env_;
  const Primacy* primacy_;  // null: there are no standbys
  FileSystem& file_system_;
  Driver& driver_;
  Store& store_;
  Commit& commit_;
  Applier& applier_;
  BusyTable& busy_;
  Journal& journal_;
};

}  // namespace shoal::meta
