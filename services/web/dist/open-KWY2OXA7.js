import{a}from"./chunk-ZNRR27BE.js";import"./chunk-UCMHGEGF.js";import"./chunk-IZ555374.js";import"./chunk-NRFKYZEV.js";import"./chunk-SQE76S5B.js";export{a as open};
