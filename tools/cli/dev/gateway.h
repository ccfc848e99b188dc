// Sets up the S3 gateway of a local development cluster, and its single account.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/dev/layout.h"

namespace shoal::cli::dev {

// The URL and the credentials with which an S3 client reaches the gateway.
struct S3Access {
  std::string endpoint, access_key, secret_key;
};

// Fails with kNotFound unless shoal-s3 is in the same directory as this program.
Status CheckGatewayInstalled();
// Returns advice on how to get shoal-s3. If this program is in a build directory, the advice ends in a build command
// that works from any directory.
std::string HowToGetGateway();
// Adds an S3 gateway to the cluster's `layout`, and saves the layout.
Status AddGateway(Layout& layout);
// Returns the gateway's URL and credentials, creating the account on first use. The keys are stored under the cluster's
// etc directory, accessible only to its owner.
Result<S3Access> AccessToGateway(const Layout& layout);
// Returns shell commands that configure aws and rclone to use the gateway.
std::string GatewayHints(const Layout& layout, const S3Access& access);

}  // namespace shoal::cli::dev
