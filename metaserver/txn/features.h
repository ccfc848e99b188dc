// Records in the metadata that a format feature (db/metadata_format.h) is in use.
#pragma once

#include <string>

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Notes in the cluster record that the metadata uses the format feature `name`, which must be in KnownFeatures(). Call
// it in every operation that writes a record that needs the feature. The name is written in the same atomic batch, so
// no disk, backup or standby has such a record without the name. The operation that first adds the name is answered
// only once it is durable.
Status UseFeature(View& view, const std::string& name);

}  // namespace shoal::meta
