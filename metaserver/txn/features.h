// The first use of a feature of the metadata (db/metadata_format.h).
#pragma once

#include <string>

#include "metaserver/txn/view.h"

namespace shoal::meta {

class Primacy;

// For every operation that writes a record of the feature, which must be a known one. The first adds the name to the
// cluster record in its own batch, so no disk, backup or standby has such a record without the name, and is answered
// when that is durable. `primacy`: null without standbys. kNotSupported: a member is not known to have the feature.
Status UseFeature(View& view, const std::string& name, const Primacy* primacy);

}  // namespace shoal::meta
