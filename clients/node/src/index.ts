export { type Check, Client } from "./client.js";
export type { Decision, Limit } from "./decision.js";
export { DeniedError, HeadroomError } from "./errors.js";
export { responseHeaders } from "./http/headers.js";
export type { OnRefusal, RefusalResponse } from "./http/hook.js";
export type { Lease } from "./lease.js";
export type {
  Abortable, Attributes, ChargeOptions, CheckOptions, ClientOptions, CostOptions, Event, RefundOptions,
  Selection, ThrottleOptions,
} from "./options.js";
export type { Override, Usage } from "./plans.js";
export type { Amounts, Reservation, ReserveOptions } from "./reservation.js";
