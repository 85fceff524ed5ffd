// The compression function of SHA-256 (FIPS 180-4, 6.2.2), for several messages: eight in the lanes of
// vectors, or two by turns with SHA instructions.

#include <cpuid.h>
#include <immintrin.h>
#include <stdint.h>
#include <string.h>

typedef uint32_t vector __attribute__((vector_size(32), aligned(1), may_alias));

static const uint32_t k[64] = {
	0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
	0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
	0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
	0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
	0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
	0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
	0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
	0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

#define ROTR(x, n) ((x) >> (n) | (x) << (32 - (n)))

static inline __attribute__((always_inline, target("avx2"))) void blocks(vector *state, unsigned char **messages, size_t size)
{
	for (size_t at = 0; at + 64 <= size; at += 64) {
		vector w[16];
		for (int lane = 0; lane < 8; lane++) {
			__builtin_prefetch(messages[lane] + at + 256);
#pragma GCC unroll 16
			for (int t = 0; t < 16; t++) {
				uint32_t word;
				memcpy(&word, messages[lane] + at + 4 * t, 4);
				word = __builtin_bswap32(word);
				memcpy((char *)&w[t] + 4 * lane, &word, 4);
			}
		}
		vector a = state[0], b = state[1], c = state[2], d = state[3], e = state[4], f = state[5], g = state[6], h = state[7];
#pragma GCC unroll 64
		for (int t = 0; t < 64; t++) {
			if (t >= 16) {
				vector x = w[(t - 15) % 16], y = w[(t - 2) % 16];
				w[t % 16] += (ROTR(x, 7) ^ ROTR(x, 18) ^ x >> 3) + w[(t - 7) % 16] + (ROTR(y, 17) ^ ROTR(y, 19) ^ y >> 10);
			}
			vector t1 = h + (ROTR(e, 6) ^ ROTR(e, 11) ^ ROTR(e, 25)) + ((e & f) ^ (~e & g)) + k[t] + w[t % 16];
			vector t2 = (ROTR(a, 2) ^ ROTR(a, 13) ^ ROTR(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
			h = g, g = f, f = e, e = d + t1, d = c, c = b, b = a, a = t1 + t2;
		}
		state[0] += a, state[1] += b, state[2] += c, state[3] += d, state[4] += e, state[5] += f, state[6] += g, state[7] += h;
	}
}

__attribute__((target("avx2"))) void multisha_avx2(void *state, unsigned char **messages, size_t size)
{
	blocks(state, messages, size);
}

// AVX-512 adds rotations and logic of three operands. Vectors of 256 bits do not lower the clock.
__attribute__((target("avx512vl"))) void multisha_avx512(void *state, unsigned char **messages, size_t size)
{
	blocks(state, messages, size);
}

// A round of SHA instructions has to wait for the one before: that of another message fits in between.
__attribute__((target("sha,sse4.1"))) void multisha_pair(void *state, unsigned char **messages, size_t size)
{
	uint32_t (*s)[8] = state;
	const __m128i big_endian = _mm_set_epi64x(0x0c0d0e0f08090a0b, 0x0405060700010203);
	__m128i abef[2], cdgh[2];
	for (int m = 0; m < 2; m++) {
		abef[m] = _mm_set_epi32(s[0][m], s[1][m], s[4][m], s[5][m]);
		cdgh[m] = _mm_set_epi32(s[2][m], s[3][m], s[6][m], s[7][m]);
	}
	for (size_t at = 0; at + 64 <= size; at += 64) {
		__m128i w[2][4], before[2][2] = {{abef[0], cdgh[0]}, {abef[1], cdgh[1]}};
#pragma GCC unroll 16
		for (int t = 0; t < 16; t++) { // four rounds each
#pragma GCC unroll 2
			for (int m = 0; m < 2; m++) {
				__m128i *words = &w[m][t % 4];
				if (t < 4) {
					*words = _mm_shuffle_epi8(_mm_loadu_si128((__m128i *)(messages[m] + at) + t), big_endian);
				} else {
					__m128i last = w[m][(t - 1) % 4], seventh = _mm_alignr_epi8(last, w[m][(t - 2) % 4], 4);
					*words = _mm_sha256msg2_epu32(_mm_add_epi32(_mm_sha256msg1_epu32(*words, w[m][(t - 3) % 4]), seventh), last);
				}
				__m128i sums = _mm_add_epi32(*words, _mm_loadu_si128((__m128i *)k + t));
				cdgh[m] = _mm_sha256rnds2_epu32(cdgh[m], abef[m], sums);
				abef[m] = _mm_sha256rnds2_epu32(abef[m], cdgh[m], _mm_unpackhi_epi64(sums, sums));
			}
		}
#pragma GCC unroll 2
		for (int m = 0; m < 2; m++) {
			abef[m] = _mm_add_epi32(abef[m], before[m][0]);
			cdgh[m] = _mm_add_epi32(cdgh[m], before[m][1]);
		}
	}
	for (int m = 0; m < 2; m++) {
		s[0][m] = _mm_extract_epi32(abef[m], 3), s[1][m] = _mm_extract_epi32(abef[m], 2);
		s[2][m] = _mm_extract_epi32(cdgh[m], 3), s[3][m] = _mm_extract_epi32(cdgh[m], 2);
		s[4][m] = _mm_extract_epi32(abef[m], 1), s[5][m] = _mm_extract_epi32(abef[m], 0);
		s[6][m] = _mm_extract_epi32(cdgh[m], 1), s[7][m] = _mm_extract_epi32(cdgh[m], 0);
	}
}

// multisha_has_sha reports whether the processor has SHA instructions.
_Bool multisha_has_sha(void)
{
	unsigned a, b, c, d;
	return __get_cpuid_count(7, 0, &a, &b, &c, &d) && b & bit_SHA;
}
