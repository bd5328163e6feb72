/**
 * The client of Headroom, a rate limiter for APIs in several regions. Start at {@link headroom.HeadroomClient}.
 */
package headroom;
