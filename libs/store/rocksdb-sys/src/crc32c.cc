// RocksDB only uses the CRC32C instruction if it is compiled for processors that all have it.
// This takes the place of its util/crc32c.cc, and decides at run time.

#include <cstring>

#include "util/crc32c.h"

#ifdef __x86_64__

#define Extend ExtendInSoftware
#include "util/crc32c.cc"
#undef Extend

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2"))) static uint32_t ExtendInHardware(uint32_t crc, const char* data, size_t size) {
  uint64_t state = ~crc;
  for (uint64_t word; size >= sizeof word; data += sizeof word, size -= sizeof word) {
    std::memcpy(&word, data, sizeof word);
    state = __builtin_ia32_crc32di(state, word);
  }
  for (; size > 0; ++data, --size) {
    state = __builtin_ia32_crc32qi(static_cast<uint32_t>(state), static_cast<uint8_t>(*data));
  }
  return ~static_cast<uint32_t>(state);
}

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return __builtin_cpu_supports("sse4.2") ? ExtendInHardware(crc, data, size) : ExtendInSoftware(crc, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c

#else
#include "util/crc32c.cc"
#endif
