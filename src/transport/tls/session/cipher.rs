//! Protects the TLS 1.3 records of one direction, in place (RFC 8446, sections 5.2 to 5.4).
//!
//! Only the raw key is stored. Its expanded form takes 0.5 KB, and computing that for each record
//! costs about as much as loading it from main memory.

use super::RECORD_BYTES_MAX;
use aws_lc_rs::aead::{self, Aad, Algorithm, LessSafeKey, MAX_TAG_LEN, UnboundKey};
use rustls::crypto::cipher::{AeadKey, Iv, Nonce, make_tls13_aad};
use rustls::{AlertDescription, ConnectionTrafficSecrets, ContentType, Error};

/// A traffic key and the sequence number of its next record.
pub(super) struct RecordCipher {
    algorithm: &'static Algorithm,
    key: AeadKey,
    iv: Iv,
    sequence: u64,
}

impl RecordCipher {
    pub fn new((sequence, secret): (u64, ConnectionTrafficSecrets)) -> Result<Self, Error> {
        let (algorithm, key, iv) = match secret {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (&aead::AES_128_GCM, key, iv),
            ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (&aead::AES_256_GCM, key, iv),
            ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => {
                (&aead::CHACHA20_POLY1305, key, iv)
            }
            _ => return Err(Error::General("unsupported cipher".to_owned())),
        };
        Ok(Self { algorithm, key, iv, sequence })
    }

    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Expands the key, and consumes a sequence number for the nonce.
    fn next_key_and_nonce(&mut self) -> Option<(LessSafeKey, aead::Nonce)> {
        let nonce = aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, self.sequence).0);
        self.sequence = self.sequence.checked_add(1)?;
        Some((LessSafeKey::new(UnboundKey::new(self.algorithm, self.key.as_ref()).ok()?), nonce))
    }

    /// Replaces the plaintext `out[start..]` with one record. On failure, removes the plaintext.
    pub fn encrypt(&mut self, typ: ContentType, out: &mut Vec<u8>, start: usize) -> Option<()> {
        let length = out.len() - start;
        let header = make_tls13_aad(length + 1 + MAX_TAG_LEN);
        let body = start + header.len();
        out.extend_from_slice(&header);
        out.copy_within(start..start + length, body);
        out[start..body].copy_from_slice(&header);
        out.push(typ.into());
        let tag = self.next_key_and_nonce().and_then(|(key, nonce)| {
            key.seal_in_place_separate_tag(nonce, Aad::from(header), &mut out[body..]).ok()
        });
        match &tag {
            Some(tag) => out.extend_from_slice(tag.as_ref()),
            None => out.truncate(start),
        }
        tag.map(drop)
    }

    /// Decrypts the body of a record. Returns its type and content, or the alert to send.
    pub fn decrypt<'a>(
        &mut self,
        body: &'a mut [u8],
    ) -> Result<(ContentType, &'a [u8]), AlertDescription> {
        let header = Aad::from(make_tls13_aad(body.len()));
        let (key, nonce) = self.next_key_and_nonce().ok_or(AlertDescription::InternalError)?;
        let padded =
            key.open_in_place(nonce, header, body).or(Err(AlertDescription::BadRecordMac))?;
        if padded.len() > RECORD_BYTES_MAX + 1 {
            return Err(AlertDescription::RecordOverflow);
        }
        // The content type is the last byte before the padding.
        let end = padded.iter().rposition(|byte| *byte != 0);
        let end = end.ok_or(AlertDescription::UnexpectedMessage)?;
        Ok((padded[end].into(), &padded[..end]))
    }
}
