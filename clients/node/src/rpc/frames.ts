const MESSAGE_BYTES_MAX = 64 << 20;
const VALUES_MAX = 2 << 20;
const DEPTH_MAX = 16;

/** For the formats from 0xc4 on: the size of the length field, and the bytes that follow whatever it says. */
const LENGTH_BYTES = [1, 2, 4, 1, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 2, 4, 2, 4];
const FIXED_BYTES = [0, 0, 0, 1, 1, 1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17, 0, 0, 0, 0, 0, 0, 0];

/**
 * Cuts a stream into whole MessagePack values of bounded size and depth. The library's own stream decoder bounds
 * neither, and allocates whatever an array's header claims.
 */
export class Frames {
  #chunks: Buffer[] = [];
  #bytes = 0;
  #values = 0;
  /** How many values each open container still lacks. The first entry stands for the message. */
  #missing = [1];
  #format = 0;
  #length = 0;
  #lengthBytesLeft = 0;
  #bodyBytesLeft = 0;

  /** The messages that this chunk completes. After an error the stream is unusable. */
  push(chunk: Buffer): Buffer[] {
    const messages: Buffer[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length; ) {
      at += this.#step(chunk, at);
      if (this.#lengthBytesLeft === 0 && this.#bodyBytesLeft === 0 && this.#missing.length === 0) {
        messages.push(this.#finish(chunk.subarray(start, at)));
        start = at;
      }
    }
    if (start < chunk.length) this.#chunks.push(chunk.subarray(start));
    return messages;
  }

  /** Returns the number of bytes that it has read. */
  #step(chunk: Buffer, at: number): number {
    if (this.#bodyBytesLeft > 0) {
      const count = Math.min(this.#bodyBytesLeft, chunk.length - at);
      this.#bodyBytesLeft -= count;
      return count;
    }
    if (this.#lengthBytesLeft > 0) {
      this.#length = this.#length * 256 + chunk[at];
      this.#lengthBytesLeft--;
    } else {
      this.#format = chunk[at];
      this.#length = 0;
      this.#lengthBytesLeft = this.#format >= 0xc4 && this.#format < 0xe0 ? LENGTH_BYTES[this.#format - 0xc4] : 0;
    }
    this.#bytes++;
    if (this.#lengthBytesLeft === 0) this.#endHeader(this.#format);
    return 1;
  }

  #endHeader(format: number): void {
    let children = 0;
    if (format < 0x80 || format >= 0xe0) this.#bodyBytesLeft = 0; // fixint
    else if (format < 0x90) children = 2 * (format & 0x0f); // fixmap
    else if (format < 0xa0) children = format & 0x0f; // fixarray
    else if (format < 0xc0) this.#bodyBytesLeft = format & 0x1f; // fixstr
    else if (format >= 0xde) children = 2 * this.#length; // map
    else if (format >= 0xdc) children = this.#length; // array
    else if (format >= 0xc4) this.#bodyBytesLeft = FIXED_BYTES[format - 0xc4] + this.#length; // bin, ext, number, str

    const missing = this.#missing;
    missing[missing.length - 1]--;
    if (children > 0) missing.push(children);
    this.#bytes += this.#bodyBytesLeft;
    this.#values += children;
    if (this.#bytes > MESSAGE_BYTES_MAX || this.#values > VALUES_MAX || missing.length > DEPTH_MAX + 1) {
      throw new RangeError("the message is too large or too deep");
    }
    while (missing.at(-1) === 0) missing.pop();
  }

  #finish(end: Buffer): Buffer {
    const message = this.#chunks.length > 0 ? Buffer.concat([...this.#chunks.splice(0), end]) : end;
    this.#bytes = this.#values = 0;
    this.#missing.push(1);
    return message;
  }
}
