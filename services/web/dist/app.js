import{re as a}from"./chunk-Q27UFENE.js";a();
