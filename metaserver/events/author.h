// Author: who has asked for an administrative change.
#pragma once

#include <string>

#include "metaserver/txn/call_info.h"

namespace shoal::meta {

// Who requested an administrative change. The key and the network address are verified; the host name and user name are
// only claimed by the client.
struct Author {
  std::string key;   // the name of the client key; empty for the cluster key
  std::string host;  // empty if no client requested the change
  std::string user;

  // Returns a description such as "ann on desk (10.0.0.7), with the key 'laptop'".
  std::string Text() const;
};

Author AuthorOf(const CallInfo& info);

}  // namespace shoal::meta
