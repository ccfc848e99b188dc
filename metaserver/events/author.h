// Author: who has asked for an administrative change.
#pragma once

#include <string>

#include "metaserver/txn/call_info.h"

namespace shoal::meta {

// The key and the address are proved. The names of host and user are the client's word. A plain value.
struct Author {
  std::string key;   // the name of a client key; empty: the cluster's
  std::string host;  // empty: nobody has asked
  std::string user;  // empty: an older client

  // "ann on desk (10.0.0.7), with the key 'laptop'"
  std::string Text() const;
};

Author AuthorOf(const CallInfo& info);

}  // namespace shoal::meta
