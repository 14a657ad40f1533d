// Which of the 256 shares of all tables a table belongs to: crc32 of its id in UTF-8, modulo 256.
// Node 20.15 and later have the first as zlib.crc32.
export function slotOf(tableId) {
  let crc = ~0;
  for (const byte of Buffer.from(tableId)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return (~crc >>> 0) % 256;
}
