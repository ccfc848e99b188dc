// The S3 gateway of a cluster on this machine, and its one account.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/dev/layout.h"

namespace shoal::cli::dev {

// A plain value.
struct S3Access {
  std::string endpoint, access_key, secret_key;
};

// kNotFound: shoal-s3 is not beside this program.
Status CheckGatewayInstalled();
// The next step then. For a program in a build directory, it ends in a command that works from any directory.
std::string HowToGetGateway();
// Gives the layout a gateway, and saves it.
Status AddGateway(Layout& layout);
// Makes the account the first time. Its keys are kept in DIR/etc, for the owner alone.
Result<S3Access> AccessToGateway(const Layout& layout);
// Shell lines that point aws and rclone at it.
std::string GatewayHints(const Layout& layout, const S3Access& access);

}  // namespace shoal::cli::dev
