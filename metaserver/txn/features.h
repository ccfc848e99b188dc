// Records in the metadata that a format feature (db/metadata_format.h) is in use.
#pragma once

#include <string>

#include "metaserver/txn/view.h"

namespace shoal::meta {

class Primacy;

// Call in every operation that writes a record of the format feature `name`, which must be in KnownFeatures(). The
// first use adds the name to the cluster record in the same batch, so no disk, backup or standby has such a record
// without the name. That operation is answered only once it is durable.
// `primacy` is null without standbys. Fails with kNotSupported if a standby is not known to support the feature.
Status UseFeature(View& view, const std::string& name, const Primacy* primacy);

}  // namespace shoal::meta
