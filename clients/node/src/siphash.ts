/** SipHash-2-4 with 128 bits of output. Its 64-bit words are pairs of 32 bits, low first, since BigInt is slow. */

const [A, B, C, D] = [0, 2, 4, 6];
const INITIAL = [0x70736575, 0x736f6d65, 0x6e646f6d ^ 0xee, 0x646f7261, 0x6e657261, 0x6c796765, 0x79746573, 0x74656462];
const v = new Uint32Array(8);

/** The highest 32 bits of the first half, by which nodes place a key. */
export function placementHash(key: Buffer, data: Buffer): number {
  absorb(key, data);
  return output(1);
}

/** Both halves under a key of zeros, with which forward auth shortens a value. */
export function hexHash(data: Buffer): string {
  absorb(Buffer.alloc(16), data);
  const first = [output(1), output(0)];
  v[B] ^= 0xdd;
  rounds(4);
  return [...first, output(1), output(0)].map((part) => part.toString(16).padStart(8, "0")).join("");
}

function absorb(key: Buffer, data: Buffer): void {
  for (let i = 0; i < 8; i++) v[i] = INITIAL[i] ^ key.readInt32LE((4 * i) % 16);
  const padded = Buffer.concat([data], data.length + 8 - (data.length % 8));
  padded[padded.length - 1] = data.length;
  for (let at = 0; at < padded.length; at += 8) {
    const low = padded.readInt32LE(at);
    const high = padded.readInt32LE(at + 4);
    v[D] ^= low;
    v[D + 1] ^= high;
    rounds(2);
    v[A] ^= low;
    v[A + 1] ^= high;
  }
  v[C] ^= 0xee;
  rounds(4);
}

function output(part: number): number {
  return (v[A + part] ^ v[B + part] ^ v[C + part] ^ v[D + part]) >>> 0;
}

function rounds(count: number): void {
  for (let i = 0; i < count; i++) {
    mix(A, B, 13);
    swap(A);
    mix(C, D, 16);
    mix(A, D, 21);
    mix(C, B, 17);
    swap(C);
  }
}

/** x += y; y = rotateLeft(y, bits) ^ x */
function mix(x: number, y: number, bits: number): void {
  const low = v[y];
  const high = v[y + 1];
  v[x] += low;
  v[x + 1] += high + (v[x] < low ? 1 : 0);
  v[y] = ((low << bits) | (high >>> (32 - bits))) ^ v[x];
  v[y + 1] = ((high << bits) | (low >>> (32 - bits))) ^ v[x + 1];
}

function swap(x: number): void {
  const low = v[x];
  v[x] = v[x + 1];
  v[x + 1] = low;
}
