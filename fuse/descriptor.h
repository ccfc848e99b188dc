// How one process gives another a copy of a file descriptor.
#pragma once

#include <sys/types.h>

#include <span>
#include <string_view>
#include <vector>

#include "common/os/descriptor.h"

namespace shoal::fuse {

// Through a Unix socket: `text` (at least one byte), with a copy of `descriptor` (-1: none). False: nobody gets it.
bool SendDescriptor(int socket, std::string_view text, int descriptor);
// As recv(2); puts a descriptor that has come with the bytes into `descriptor`.
ssize_t ReceiveDescriptor(int socket, char* bytes, size_t size, int flags, Descriptor* descriptor);

// The same for up to eight.
bool SendDescriptors(int socket, std::string_view text, std::span<const int> descriptors);
ssize_t ReceiveDescriptors(int socket, char* bytes, size_t size, int flags, std::vector<Descriptor>* descriptors);

}  // namespace shoal::fuse
