// Serializes the JSON answers of the command line and of the metaserver's web page.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal {

// Serializes `answer`, with `indent` as for nlohmann's dump(). It adds members for two things that JSON can't carry.
//
// Numbers above 2^53 lose digits in browsers and jq, so ids ("inode", "chunk", ...) also appear as strings
// ("inode_text").
//
// Invalid UTF-8 in a string becomes \xNN, so such a name ("path", ...) also appears in base64 ("path_b64"). A name that
// is already in base64 (see PutName in values.h) is left unchanged.
std::string JsonText(const nlohmann::ordered_json& answer, int indent = -1);

}  // namespace shoal
