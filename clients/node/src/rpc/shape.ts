/** Readers for the parts of a result. A node's answer is checked like any other input. */

import { HeadroomError } from "../errors.js";

export type Fields = Record<string, unknown>;

function unexpected(expected: string): never {
  throw new HeadroomError("INTERNAL", `the node's answer lacks ${expected}`);
}

export const map = (value: unknown): Fields =>
  typeof value === "object" && value !== null ? (value as Fields) : unexpected("a map");

export const list = (value: unknown): unknown[] => (Array.isArray(value) ? value : unexpected("an array"));

export const text = (value: unknown): string => (typeof value === "string" ? value : unexpected("a text"));

export const flag = (value: unknown): boolean => (typeof value === "boolean" ? value : unexpected("a boolean"));

export const integer = (value: unknown): number =>
  Number.isSafeInteger(value) ? (value as number) : unexpected("an integer");

export const bytes = (value: unknown, length: number): Buffer =>
  value instanceof Uint8Array && value.length === length ? Buffer.from(value) : unexpected(`${length} bytes`);

export function optional<T>(read: (value: unknown) => T, value: unknown): T | undefined {
  return value === undefined || value === null ? undefined : read(value);
}
