// CoreContext: references to the metaserver's core objects, which most components need.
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

// References to the metaserver's core objects, which outlive all components. A component inherits from this privately,
// and gets any other components that it needs as constructor arguments. Namespace thread; made by Parts.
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
